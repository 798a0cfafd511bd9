// Package demo runs a small cluster on this machine with customers who use it, for somebody who wants to see what happens when a node
// dies or a module moves. It leaves nothing behind.
package demo
