// Package money has types that a contract takes from another package.
package money

type Amount struct{ Cents int64 }

type Pair[A, B any] struct {
	First  A
	Second B
}
