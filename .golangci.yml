version: "2"

run:
  allow-parallel-runners: true # of other checkouts on the same machine

linters:
  default: standard
  enable:
    - bodyclose
    - depguard
    - errorlint
    - exhaustive
    - forbidigo
    - gocritic
    - misspell
    - noctx
    - nolintlint
    - rowserrcheck
    - sloglint
    - testifylint
    - unconvert
    - usestdlibvars
    - wastedassign
  settings:
    depguard:
      rules:
        # imports_test.go holds who may import whom inside the house; these are for the outside.
        main:
          deny:
            - {pkg: github.com/go-kit/kit/circuitbreaker, desc: links libraries nobody keeps}
            - {pkg: github.com/go-kit/log, desc: use log/slog}
            - {pkg: github.com/pkg/errors, desc: use errors and fmt}
            - {pkg: math/rand$, desc: use math/rand/v2}
            - {pkg: github.com/stretchr/testify/assert, desc: use require}
    errcheck:
      # Writing to a terminal or a client that is gone leaves nobody to tell.
      exclude-functions: [fmt.Fprintln, fmt.Fprintf, fmt.Fprint, holon/modules/modulestest.Refused]
    exhaustive:
      default-signifies-exhaustive: true
      ignore-types: (reflect\.Kind|ast\.NodeType)
    forbidigo:
      forbid:
        - {pattern: '^time\.Sleep$', msg: wait for a state}
        - {pattern: '^http\.(Get|Post|Head|PostForm)$', msg: give the request a context}
        - {pattern: '^testing\.Short$', msg: declare the tier with testenv.Slow or testenv.Deep}
        - {pattern: '^os\.Exit$', msg: only main exits}
        - {pattern: '^slog\.(Default|Info|Warn|Error|Debug)$', msg: inject a logger}
      analyze-types: true
    sloglint:
      static-msg: true
      msg-style: lowercased
  exclusions:
    generated: strict
    rules:
      - {path: main\.go, text: only main exits, linters: [forbidigo]}
      - {path: main_test\.go, text: only main exits, linters: [forbidigo]}
      - {path: testenv\.go, text: testing.Short, linters: [forbidigo]}
      - {path: _test\.go, linters: [noctx, bodyclose, misspell]}
      # What a test leaves open is gone with it.
      - {path: _test\.go, text: 'Close|Rollback', linters: [errcheck]}
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
