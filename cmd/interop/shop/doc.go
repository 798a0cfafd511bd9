// Package shop runs the example program in cmd/shop as processes: in several placements, killed while it pays, and restored.
package shop
