// Package parts lets the event log run a batch of event handlers as independent parts of one write. It is machinery of storage and its
// subpackages, and is internal so that modules cannot use it.
package parts

import "context"

// Runner is implemented by the value that contract.TransactionOf returns inside a write function.
type Runner interface {
	// RunParts calls run with the numbers from 0 to count-1, and stops at an error that it cannot undo. An error before the first
	// statement of any part stops it too.
	//
	// With pipelined, parts that only write share one round trip to PostgreSQL, and see no error of a statement. If such a part or one
	// of its statements fails, only that part is undone, and its number is in undone. To see the statement's error, run the part again
	// in a write of its own.
	//
	// The parts from the number independent on may depend on all earlier parts, and are optional. RunParts leaves out the rest of them
	// after a failure, or when time is up. Their numbers are in undone too.
	RunParts(ctx context.Context, count, independent int, pipelined bool, run func(i int) error) (undone []int, err error)
}
