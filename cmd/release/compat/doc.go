// Package compat tests that programs and clients written for the latest release still work. Run it with `make compat`.
//
//   - TestOpenAPI compares the current public HTTP API with the released one in testdata/openapi.json.
//   - TestKeptProgramStillWorks builds and tests the program in testdata/programs, which uses what the release's user docs show.
//
// It does not guard the Go names that those docs leave out, which may change in any release.
package compat
