// Generate writes the method descriptors, the client and the handlers for the interfaces of a module's contract. Put this line into
// the contract's package:
//
//	//go:generate go run holon/cmd/generate
//
// It reads every exported interface of the package that is not marked //holon:skip, and writes two files:
//
//   - methods.gen.go in the package has a contract.Method variable for each method, and the variable methods that lists them.
//   - calls.gen.go has NewClient and Methods, for the module's declaration. It goes into the folder internal/api if there is one,
//     and otherwise into the folder NAMEfx, where NAME is the package's name.
//
// A method has the form Name(context.Context, Request) (Reply, error). A comment above it sets options:
//
//	//holon:idempotent callers=gateway,order
//
// The options are:
//
//	idempotent    a second call has no further effect, so a call may be retried
//	callers=A,B   who may call the method: module names, gateway (for routes), node (for commands), or none; by default gateway
//	name=NAME     the name on the wire, without the module prefix; by default the method's name in snake_case
//	var=NAME      the name of the contract.Method variable; by default the method's name
//	nomiddleware  no middleware wraps the handler
//
// Usage:
//
//	go run holon/cmd/generate [-check] [folder | folder/...]...
//
// The default is the current folder. With -check it writes nothing, and fails if a file is out of date.
//
// It heeds the build tags that it was built with. Put them into GOFLAGS, because "go generate -tags" does not pass them on.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"holon/cmd/internal/develop/generate"
)

func main() {
	check := flag.Bool("check", false, "write nothing, and fail if a generated file is out of date")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: go run holon/cmd/generate [-check] [folder | folder/...]...\nFor more, run: go doc holon/cmd/generate")
		flag.PrintDefaults()
	}
	flag.Parse()
	patterns := flag.Args()
	if len(patterns) == 0 {
		patterns = []string{"."}
	}
	action := generate.Write
	if *check {
		action = generate.Check
	}
	var err error
	for _, pattern := range patterns {
		err = errors.Join(err, forEachContractDir(pattern, action))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// forEachContractDir calls action for the folder that pattern names. If pattern ends in "...", it calls action for each contract in or
// below that folder.
func forEachContractDir(pattern string, action func(dir string) error) error {
	// Errors must show absolute paths, because go generate runs this command in each package's folder.
	root, err := filepath.Abs(strings.TrimSuffix(pattern, "..."))
	if err != nil {
		return err
	}
	dirs := []string{root}
	if strings.HasSuffix(pattern, "...") {
		dirs, err = generate.FindContractDirs(root)
	}
	for _, dir := range dirs {
		err = errors.Join(err, action(dir))
	}
	return err
}
