// Package operate has the commands that change or configure nodes and clusters, such as drain, move, config and token.
package operate
