// Package compat tests that programs and clients written for the latest release still work. Run it with `make compat`.
//
//   - TestAPI compares the current Go API with the released one in testdata/api.
//   - TestOpenAPI compares the current public HTTP API with the released one in testdata/openapi.json.
//   - TestFirstReleaseProgramStillWorks builds and tests testdata/program, a team's modules as written for release 0.1.
//
// Names that were added since the release may still change or be removed. `make keep` records them when the next release is made.
package compat
