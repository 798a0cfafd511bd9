// Package cli is the command line. Each verb has a file; root.go lists them.
package cli
