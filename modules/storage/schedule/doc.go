// Package schedule runs a module's work at calendar times, and records the runs in the module's database. An author needs only [Schedule],
// for modules.Schedules. The other names are the kernel's.
//
// Each run happens on one node: the one that has the module's data, or one of those that share it. Runs of one schedule do not overlap if
// they return when their context ends. The exception is a short overlap after a node was frozen and the others took it for dead. One run
// makes up for all times that passed while the module did not run, or while the previous run was still working. An interrupted run starts
// again, so it must recognise the work that it has already done.
package schedule
