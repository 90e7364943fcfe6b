name: Prepare a Debian container
description: Installs what the npm scripts need to fetch their servers and tools.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - shell: bash
      run: |
        # The folder belongs to the runner's user, and the container runs as root.
        git config --system --add safe.directory '*'
