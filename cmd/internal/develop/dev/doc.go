// Package dev runs a program from its source, and builds and restarts it whenever the source changes. dev.go has the loop.
package dev
