// Package compat tests that programs and clients written for the latest release still work. testdata/api is that release's Go API,
// testdata/openapi.json is its public HTTP API, and testdata/program has a team's modules as they were written for release 0.1.
//
// Names that were added since the release may change or vanish. `make keep` records them when the next release is made.
package compat
