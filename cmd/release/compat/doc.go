// Package compat tests that programs and clients written for the latest release still work. Run it with `make compat`.
//
//   - TestAPI compares the current Go API with the released one in testdata/api.
//   - TestOpenAPI compares the current public HTTP API with the released one in testdata/openapi.json.
//   - TestFirstReleaseProgramStillWorks builds and tests testdata/programs/0.1, a team's modules for a release without scaffolds.
//   - TestScaffoldedProgramsStillWork builds and tests the other programs in testdata/programs, one for each later release. They
//     are the output of that release's `new program` and `new module`. Only the modules mail of 0.4 and checkout of 0.5 come from
//     no scaffold.
//
// Names that were added since the release may still change or be removed. `make keep` records them when the next release is made.
package compat
