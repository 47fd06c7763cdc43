# Each target installs its own dependencies. A new machine only needs make and Python 3.11 or later.
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
FROM ?= 0
SEEDS ?= 1000
# Real components mostly wait, so there is one more test process than there are cores. With more
# processes, the federations starve each other and the run takes longer.
WORKERS = $(shell $(PYTHON) -c 'import os; print(os.cpu_count() + 1)')
# The soak tests run on these Kubernetes versions in addition to the one in tools/go/kubernetes.
VERSIONS ?= 1.32 1.37
CLUSTER_TESTS := tests/control_planes tests/containers
# The soak tests record their results in this folder, and do not repeat a test that has passed on
# the current code. SINCE=COMMIT also accepts results from that commit and later commits.
JOURNAL ?= .soak
RESUME = --journal=$(JOURNAL) --journal-since=$(SINCE)

PYTEST := $(BIN)/python -m pytest
# Fast tests are never retried.
FAST = $(PYTEST) -p no:rerunfailures --dist worksteal
# The tests of a module share clusters, so they run in one process. A failed test is retried once,
# and the summary lists it as RERUN with the traceback of its first failure.
SLOW = $(PYTEST) -n $(WORKERS) --dist loadfile --no-loadscope-reorder \
	--reruns 1 --rerun-show-tracebacks -r aR --durations 20 --durations-min 5

.PHONY: help demo demo-kubernetes docs docs-serve lint lock check test test-e2e test-soak soak-summary soak-reset test-all test-kubernetes sim seeds chaos differential conformance parts chart image wheel plugin release bench bench-full clean

help:
	@echo "make demo             show mcs with two simulated clusters in this terminal"
	@echo "make demo-kubernetes  run the demo with Argo on two real control planes"
	@echo "make docs             build the manual as a site in site/, and fail on a broken link"
	@echo "make docs-serve       serve the manual at http://localhost:8000, with search"
	@echo "make check            run the linter, mypy, and the fast tests that need no nats-server"
	@echo "make test             run the fast tests, which need only Python packages"
	@echo "make test-e2e         run the end-to-end tests on real control planes (needs root)"
	@echo "make test-soak        run or resume the long tests (SINCE=COMMIT keeps results of earlier commits)"
	@echo "                      TESTS=tests/chaos limits any test target to some files or folders"
	@echo "make soak-summary     show which long tests have passed, failed or not run, and on which commits"
	@echo "make soak-reset       delete the results of the long tests, so that the next run starts afresh"
	@echo "make test-kubernetes VERSION=1.33   run the cluster tests on another Kubernetes version"
	@echo "make sim SEEDS=1000   run or resume the simulator on many seeds (FROM=… sets the first seed)"
	@echo "make seeds            replace seeds that no longer catch their planted defect (DEFECT=text)"
	@echo "make chaos SEED=7     kill and pause real processes at random (SECONDS=… sets the duration)"
	@echo "make differential SEED=7 CASES=300   compare plain and elected pods on three control planes"
	@echo "make conformance      run Kubernetes' own tests with remote pods (FOCUS=regex selects tests)"
	@echo "make chart            regenerate the Helm chart after changing manifests or options"
	@echo "make image            build a reproducible image for amd64 and arm64 (IMAGE=… pushes it)"
	@echo "make plugin URL=…     build the Krew archive and manifest for this platform in dist/"
	@echo "make release URL=…    build all release files in dist/, with checksums, SBOM and notes"
	@echo "make lock             pin the image's dependencies with hashes (ARGS=--upgrade updates them)"
	@echo "make bench            run the short benchmarks and compare them with baselines (15 minutes)"
	@echo "make bench-full       run all benchmarks and update the manual (needs an idle machine)"

$(VENV)/ready: pyproject.toml
	$(PYTHON) -c 'import sys; sys.exit(sys.version_info < (3, 11) and "mcs needs Python 3.11 or later")'
	test -x $(BIN)/python || $(PYTHON) -m venv $(VENV)
	$(BIN)/python -m pip install --quiet --upgrade 'pip>=25.1'
	$(BIN)/python -m pip install --quiet --editable '.[demo,otel,parquet]' --group dev
	touch $@

demo: $(VENV)/ready
	$(BIN)/mcs demo $(ARGS)

demo-kubernetes: $(VENV)/ready
	$(BIN)/python -m tools.demo.demo_kubernetes $(ARGS)

docs: $(VENV)/ready
	$(BIN)/zensical build --clean --strict

docs-serve: $(VENV)/ready
	$(BIN)/zensical serve $(ARGS)

lint: $(VENV)/ready
	$(BIN)/ruff format --check --quiet .
	$(BIN)/ruff check --quiet .
	$(BIN)/mypy

check: lint
	$(FAST) -q -n auto -m 'not (live or e2e or soak)' $(TESTS)

test: $(VENV)/ready
	$(FAST) -n $(WORKERS) -m 'not (e2e or soak)' $(TESTS)

# These clusters are small, so their Go programs can use more memory to save CPU time.
test-e2e: export GOGC ?= 400
test-e2e: $(VENV)/ready
	$(SLOW) -m e2e $(TESTS)

# With TESTS=…, the other Kubernetes versions are skipped, because each takes long to compile.
# Otherwise, a failure does not prevent the remaining versions from running.
test-soak: $(VENV)/ready
ifdef TESTS
	$(SLOW) $(RESUME) -m soak $(TESTS)
else
	trap 'exit 130' INT; status=0; $(MAKE) test-soak TESTS=tests || status=1; \
	for version in $(VERSIONS); do $(MAKE) test-kubernetes VERSION=$$version || status=1; done; \
	$(MAKE) soak-summary && exit $$status
endif

soak-summary: $(VENV)/ready
	$(BIN)/python -m tests.journal.summary $(RESUME) --versions='$(VERSIONS)' $(CLUSTER_TESTS)

soak-reset:
	rm -f $(JOURNAL)/journal.jsonl

test-all: test-e2e test-soak

# Kubernetes is compiled if neither KUBEBUILDER_ASSETS nor conda-forge has that version.
test-kubernetes: export MCS_KUBERNETES = $(VERSION)
test-kubernetes: $(VENV)/ready
	$(SLOW) $(RESUME) -m kubernetes $(or $(TESTS),$(CLUSTER_TESTS))

chaos: $(VENV)/ready
	MCS_CHAOS_SECONDS=$(or $(SECONDS),120) MCS_CHAOS_SEED=$(or $(SEED),1) $(PYTEST) tests/chaos

differential: $(VENV)/ready
	MCS_DIFFERENTIAL_SEED=$(or $(SEED),1) MCS_DIFFERENTIAL_FROM=$(FROM) \
		MCS_DIFFERENTIAL_CASES=$(or $(CASES),300) $(PYTEST) -s tests/differential/test_differential.py

# Make and the shell must not expand FOCUS, because it is a regular expression.
conformance: export MCS_CONFORMANCE_FOCUS := $(value FOCUS)
conformance: $(VENV)/ready
	$(BIN)/python -m tools.conformance --focus="$$MCS_CONFORMANCE_FOCUS" $(ARGS)

sim: $(VENV)/ready
	$(BIN)/python -m simulator --from $(FROM) --seeds $(SEEDS) --journal .sim/$(FROM)-$(SEEDS).jsonl $(ARGS)

seeds: $(VENV)/ready
	$(BIN)/python -m tests.defects.detection "$(DEFECT)"

parts: $(VENV)/ready
	$(BIN)/python -m tools.installation.requirements

chart: $(VENV)/ready
	$(BIN)/python -m tools.packaging.chart

# This target needs a multi-platform builder, which `docker buildx create --use` creates.
# To make the image reproducible, all timestamps are set to the time of the commit. Provenance
# attestations are turned off because they contain the time of the build.
image: OUTPUT = $(if $(IMAGE),type=registry,type=oci$(comma)dest=dist/image.tar)
image: comma := ,
image:
	mkdir -p dist
	docker buildx build --platform linux/amd64,linux/arm64 --provenance=false \
		--build-arg SOURCE_DATE_EPOCH=$$(git log -1 --format=%ct) $(if $(IMAGE),--tag $(IMAGE)) \
		--output $(OUTPUT),rewrite-timestamp=true .

# Releases are built in an environment that contains only locked packages, as the image is, so that
# rebuilding a commit later uses the same versions.
LOCKED := build/locked
$(LOCKED)/ready: $(wildcard deploy/image/*requirements.txt)
	$(PYTHON) -m venv --clear $(LOCKED)
	$(LOCKED)/bin/pip install --quiet --only-binary :all: --require-hashes \
		$(addprefix --requirement ,$^)
	touch $@

wheel plugin release: export SOURCE_DATE_EPOCH = $(shell git log -1 --format=%ct)

# Build a pure Python wheel, and Linux wheels with the C kernel for x86_64 and aarch64. The build
# runs in a copy of the source, because the library has the same file name on every platform and
# would overwrite the one in the working tree.
BUILD := $(CURDIR)/$(LOCKED)/bin/python -m hatchling build --target wheel --directory $(CURDIR)/dist
wheel: $(LOCKED)/ready
	rm -rf build/source dist/mcs-*
	mkdir -p build/source && git archive HEAD | tar -x -C build/source
	cd build/source && $(BUILD) --no-hooks
	cd build/source && _PYTHON_HOST_PLATFORM=manylinux_2_17_x86_64 $(BUILD)
	cd build/source && _PYTHON_HOST_PLATFORM=manylinux_2_17_aarch64 $(BUILD)

# URL is the base address from which users will download the archives.
plugin: wheel
	$(LOCKED)/bin/pip install --quiet --force-reinstall --no-deps --no-index --find-links dist mcs
	$(LOCKED)/bin/python -m tools.packaging.krew_plugin $(URL)

release: plugin image
	test -z "$$(git status --porcelain)" # a release requires a clean working tree
	$(LOCKED)/bin/cyclonedx-py requirements --pyproject pyproject.toml --output-reproducible \
		--output-file dist/mcs.cdx.json deploy/image/requirements.txt
	$(LOCKED)/bin/python -m tools.packaging.release

$(VENV)/bench: $(VENV)/ready
	$(BIN)/python -m pip install --quiet --group bench
	touch $@

bench: $(VENV)/bench
	$(BIN)/python -m bench --short $(ARGS)

bench-full: $(VENV)/bench
	$(BIN)/python -m bench --keep $(ARGS)
	$(BIN)/python -m bench.performance_page

# A locked version changes only if pyproject.toml requires it. ARGS=--upgrade updates all versions.
LOCK := uv pip compile --quiet --universal --generate-hashes --no-header --no-annotate pyproject.toml
lock: $(VENV)/ready
	$(BIN)/$(LOCK) --extra otel $(ARGS) --output-file deploy/image/requirements.txt
	$(BIN)/$(subst pyproject.toml,--group image --group compiler,$(LOCK)) $(ARGS) \
		--constraint deploy/image/requirements.txt --output-file deploy/image/build-requirements.txt

clean:
	rm -rf $(VENV) build dist site .cache .mypy_cache .ruff_cache .pytest_cache .hypothesis
