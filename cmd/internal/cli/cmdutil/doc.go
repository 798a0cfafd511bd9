// Package cmdutil holds what several groups of commands share: finding and calling nodes, common flags, signals and output.
package cmdutil
