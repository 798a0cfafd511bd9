// Package loader reads and validates the settings of a node and of its modules.
//
// [Load], which package cmd calls, reads [Sources] into [Config], which holds the node's own settings, and into one [Section] for each
// module. In a [Named] section, such as outlets, the user chooses the names of the groups. [AddFlags] defines the flags, and [Reference]
// generates a file that documents every setting. An unknown key or a bad value is an [Error] that shows where it was set.
//
// Load first indexes the structs (schema.go). It then applies the file (yaml_parser.go, yaml_decoder.go), the variables (env.go) and
// the flags (flags.go), and validates the result (validation.go). Package configs describes the tags of a struct.
//
// This package reads the variables itself, with the same code as the flags and the file. That code is needed anyway, to report unknown
// settings and for "holon config show". A library would add a second set of rules for names and error messages.
package loader
