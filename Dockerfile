# This image runs `mcs agent` and `mcs scheduler`. `mcs manifests` prints the YAML that deploys it.
# To build it for this machine, run:
#     docker build --tag mcs:0.1.0 .
# `make image` builds it reproducibly for amd64 and arm64.
# To update the base image, look up its current digest:
#     docker buildx imagetools inspect python:3.11-slim
ARG PYTHON=python:3.11-slim@sha256:a630a63cdb314e2d138a2fca3e375e319e8568346ffafac5b980f888630ac4f1

FROM ${PYTHON} AS build
WORKDIR /src
# `make lock` generates both requirements files. Only wheels are installed, because the build
# dependencies of a source distribution are not locked.
COPY deploy/image deploy/image
ENV PIP_NO_CACHE_DIR=1 PIP_ONLY_BINARY=:all: PATH=/opt/build/bin:$PATH
# Without these two variables, compiled Python files would differ between builds in their
# timestamps and in the order of set elements.
ARG SOURCE_DATE_EPOCH=0
ENV SOURCE_DATE_EPOCH=$SOURCE_DATE_EPOCH PYTHONHASHSEED=0
RUN python -m venv /opt/build \
    && pip install --require-hashes --requirement deploy/image/build-requirements.txt
RUN python -m venv --without-pip /opt/mcs \
    && pip --python /opt/mcs install --require-hashes --requirement deploy/image/requirements.txt
# `.dockerignore` selects the files. They include parts of `.git`, if it exists, from which the build
# reads the commit that `mcs version` shows.
COPY . .
RUN pip wheel --no-deps --no-build-isolation --wheel-dir dist . \
    && pip --python /opt/mcs install --no-deps --no-index dist/*.whl \
    && cyclonedx-py environment --pyproject pyproject.toml --output-reproducible \
        --output-file /opt/mcs/sbom.cdx.json /opt/mcs

FROM ${PYTHON}
# The base image has no bytecode for the standard library. Compiling it at each start would cost
# every stand-in pod half a second of CPU time and 4 MiB of memory.
RUN PYTHONHASHSEED=0 python -B -m compileall -q --invalidation-mode unchecked-hash \
    -x '/(site-packages|idlelib|lib2to3|tkinter|test)/' \
    "$(python -B -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/mcs /opt/mcs
ENV PATH=/opt/mcs/bin:$PATH PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
USER 65532:65532
ENTRYPOINT ["mcs"]
CMD ["--help"]
