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
