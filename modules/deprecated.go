package modules

import "go.uber.org/fx"

// Deprecated: Use [StatusTable].
//
//go:fix inline
type Board = StatusTable

// Deprecated: Use [NewStatusTable].
//
//go:fix inline
func NewBoard() *StatusTable { return NewStatusTable() }

// Deprecated: Use [ProvideState].
//
//go:fix inline
func Presents(constructor any) fx.Option { return ProvideState(constructor) }
