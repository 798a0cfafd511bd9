// Package move moves a module from one running node to another. Source leads a move away from its node, and Target follows one to its
// node. Package moves has their records, and docs/design/move.md the steps.
//
// # Rules
//
// The source decides each move once: it records "given", or it gives the move up for good. A crash before the record counts as giving up.
// The target starts a module that has a file only after it has heard "given". It discards a whole copy only after it has heard that the
// store is served elsewhere. So a lost message delays a move, and cannot make two homes.
//
// Both sides keep trying until they agree: the source repeats "given", and a target that hears nothing asks.
package move
