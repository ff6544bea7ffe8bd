version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /tools/site]
    schedule:
      interval: weekly
    # A range that already allows the new version stays, so users keep their older clients.
    versioning-strategy: increase-if-necessary
    commit-message:
      prefix: build
      include: scope
    # A major update gets its own pull request.
    groups:
      production:
        dependency-type: production
        update-types: [minor, patch]
      development:
        dependency-type: development
        update-types: [minor, patch]
    ignore:
      # These aliases pin the oldest supported clients.
      - dependency-name: "*-oldest"
      # The major version of Node is chosen together with the workflows and the deployables.
      - dependency-name: node
        update-types: ["version-update:semver-major"]
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/setup]
    schedule:
      interval: weekly
    commit-message:
      prefix: ci
      include: scope
    groups:
      actions:
        patterns: ["*"]
