# Outside the gate, because a new advisory must not fail an unrelated change.
name: Audit

on:
  schedule:
    - cron: '43 4 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      # The libraries that the package bundles are dev dependencies too.
      - run: npm audit --package-lock-only --include=dev --audit-level=high
