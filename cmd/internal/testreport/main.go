// Command testreport reads the output of go test -json, and prints it for a person. holon's Makefile uses it; it is no part of a program.
//
// It prints a line for each package and the output of each failed test. It ends with the slowest tests, the reasons for skipped tests,
// and the commands that repeat the failed ones. Its argument is the make command that ran the tests. It never decides which tests run,
// or whether the run has passed: that is the exit code of go test.
package main

import (
	"fmt"
	"os"
	"strings"
)

func main() {
	r := newReport(os.Stdout, strings.Join(os.Args[1:], " "))
	if err := r.read(os.Stdin); err != nil {
		fmt.Fprintln(os.Stderr, "testreport: read the output of go test -json:", err)
		os.Exit(1)
	}
	r.printSummary()
}
