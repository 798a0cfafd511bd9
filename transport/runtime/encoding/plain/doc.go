// Package plain says which types can cross to another node without loss.
package plain
