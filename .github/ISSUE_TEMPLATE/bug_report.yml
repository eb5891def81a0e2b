name: Bug report
description: Report something that does not work as documented.
body:
  - type: markdown
    attributes:
      value: |
        Do not report a vulnerability here; follow `SECURITY.md` in the root of the repository instead.
        Remove tokens, private keys and private data from anything that you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened?
      description: Say what you did, what you expected, and what happened instead.
    validations:
      required: true
  - type: input
    id: version
    attributes:
      label: Version
      description: The output of `drafty --version` and your operating system. For a checkout, add the commit.
    validations:
      required: true
  - type: textarea
    id: explain
    attributes:
      label: Output of drafty explain
      description: If a cluster is involved, run `drafty explain` while the problem lasts.
      render: text
  - type: input
    id: seed
    attributes:
      label: Simulator seed
      description: For a simulator failure, the seed and any other options. A seed replays only on the same commit.
      placeholder: deno task sim --seed 42
