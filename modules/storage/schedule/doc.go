// Package schedule runs a module's work at times of the calendar, and remembers in the module's database when it ran.
//
// A run happens once for all nodes: on the one that has the module's data, or on one of those that share it. Runs of one schedule do not
// overlap if they return when their context ends, but for a moment after a node was frozen that others took for dead. Times that pass while
// the module does not run, or while a run is still at work, are made up for by one run. A run that is interrupted is begun again, so it must be
// able to find what it has done already.
package schedule
