// Package compat holds what programs count on that were written for an earlier release, and the tests that fail when one of
// them would break: testdata/api is the Go API of every package that a program can import, testdata/openapi.json the public
// HTTP API, testdata/program a team's modules as they were written for the first release.
//
// Every commit on main is a release, so an addition fails the tests too, until `make keep` has written it down.
package compat
