// Package program describes a binary and its process, for all other packages below cmd. [Program] holds the name, version, modules,
// brokers and custom commands. [CommandEnvironment] adds the standard streams and the variables, so that tests can supply their own.
package program
