name: Set up
description: Installs Node.js and the programs that the tests start.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v5
      with:
        node-version: 24
        cache: npm
    - uses: hashicorp/setup-terraform@v3
      with:
        terraform_wrapper: false
    - shell: bash
      run: |
        sudo apt-get update
        sudo apt-get install --yes --no-install-recommends redis-server postgresql pgbouncer prometheus
        echo "CHROMIUM=$(command -v google-chrome)" >> "$GITHUB_ENV"
