name: Set up
description: Installs Node.js and the programs that the tests start.
inputs:
  tier:
    description: Set to release to add the programs of the release tier.
    default: ""
  postgres:
    description: The major version of Postgres that the tests start. The default is the runner's version.
    default: ""
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 26
        cache: npm
    - uses: hashicorp/setup-terraform@v3
      with:
        terraform_wrapper: false
    # .ci/install takes Google's Terraform provider from conda-forge, which also has each version of Postgres.
    - if: inputs.tier != '' || inputs.postgres != ''
      uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - if: inputs.postgres != ''
      shell: bash
      env:
        VERSION: ${{ inputs.postgres }}
      run: |
        # The tests prefer Ubuntu's server to any other on PATH.
        sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq --yes remove postgresql-common
        micromamba create --quiet --yes --prefix "$RUNNER_TEMP/postgres" --override-channels --channel conda-forge "postgresql=$VERSION"
        echo "$RUNNER_TEMP/postgres/bin" >> "$GITHUB_PATH"
    # Google's provider applies only inside a network namespace, which Ubuntu denies to users by default.
    - if: inputs.tier != ''
      shell: bash
      run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
    - shell: bash
      env:
        TIER: ${{ inputs.tier }}
      run: |
        export CHROMIUM=$(command -v google-chrome)
        echo "CHROMIUM=$CHROMIUM" >> "$GITHUB_ENV"
        programs=$(.ci/install "$TIER")
        echo "PATH=$PATH:$programs" >> "$GITHUB_ENV"
