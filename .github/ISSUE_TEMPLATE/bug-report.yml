name: Bug report
description: Report a wrong result, a crash or an error that you did not expect
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Do not report a vulnerability here. Use **Report a vulnerability** on this repository's **Security** tab.
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: Include what you expected instead, and the error's code and message.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
      description: A short program or a few commands help most. Remove secrets and private data from them.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version and runtime
      description: The output of `npx quorlite --version`, your runtime with its version, and your operating system.
    validations:
      required: true
  - type: dropdown
    id: use
    attributes:
      label: How do you use Quorlite?
      multiple: true
      options:
        - Drop-in driver
        - Embedded node
        - Server, with a remote client
        - Durable Object
        - Browser
  - type: textarea
    id: doctor
    attributes:
      label: Output of quorlite doctor
      description: |
        If the cluster is running, run `npx quorlite doctor URL` with the URL of any node. Add `--token file:PATH` if it needs a token.
        Otherwise, run `npx quorlite doctor` on the affected machine, with the flags that you pass to `quorlite serve`.

        The output contains no secrets, tokens or keys. It does name hosts, paths, buckets and databases, so replace those that are private.
        If you cannot run the command, say why.
      render: text
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: The nodes' log lines from around that time. Check them for private data first.
      render: text
