// Package shop runs the example program in docs/examples/shop as processes: in several placements, killed while it pays, and restored.
package shop
