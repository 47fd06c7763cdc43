name: Run tests
description: Installs Python and micromamba, and runs a command as root, which real kubelets require.
inputs:
  command:
    description: The command that runs the tests.
    required: true
runs:
  using: composite
  steps:
    - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
      with:
        python-version: "3.11"
    # GitHub's Ubuntu images include Miniconda.
    - name: Install micromamba
      shell: bash
      run: |
        "$CONDA/bin/conda" create --quiet --yes --prefix "$RUNNER_TEMP/micromamba" \
          --override-channels --channel conda-forge micromamba
        sudo install "$RUNNER_TEMP/micromamba/bin/micromamba" /usr/local/bin/
    - name: Run the tests
      shell: bash
      env:
        COMMAND: ${{ inputs.command }}
      run: |
        sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
        sudo env "PATH=$PATH" bash -c "$COMMAND"
