// Package moves keeps what a data dir knows of modules that have moved between nodes, and does the durable steps of a move on both sides.
// It talks to nobody.
//
// # Files
//
//	moves.json          the records of all nodes of the data dir
//	incoming/order.db   a copy that is arriving, or is whole and waits for the hand-over
//	moved/order.db      the last copy of a module that has moved away
//
// The note order.store stays when a module leaves. So a release that knows no moves finds the store missing, and refuses to start.
//
// # Crashes
//
// A step that moves a file first records its intent, then renames the file, and then records the outcome. The rename decides: whoever
// reads the records looks where the file is. So no release can open a store that counts as given. Book.Start finishes what is left.
package moves
