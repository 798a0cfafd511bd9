//go:build !race

package testenv

// Race is true if the tests were built with the race detector.
const Race = false
