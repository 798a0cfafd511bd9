package formats

import "regexp"

var moduleNamePattern = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,39}$`)

// IsModuleName reports whether name is a valid module name: 1 to 40 lower-case letters, digits, dashes and underscores, beginning with
// a letter. Such a name works on the command line, in file names, as a PostgreSQL schema, as a section of the settings and as a metric
// label.
func IsModuleName(name string) bool { return moduleNamePattern.MatchString(name) }
