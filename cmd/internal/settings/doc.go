// Package settings joins the configuration with a program's modules, and derives from both what a node needs: its address, database,
// trusted authorities and limits. Package configs does the parsing.
package settings
