// Package broker tests the kinds of broker against servers that it starts, and measures them.
package broker
