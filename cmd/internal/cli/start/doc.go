// Package start has the commands that start a program: run, dev, new and demo.
package start
