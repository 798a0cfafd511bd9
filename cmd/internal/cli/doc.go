// Package cli is the command line. root.go lists the commands under the headings of --help, and each heading has a folder here.
package cli
