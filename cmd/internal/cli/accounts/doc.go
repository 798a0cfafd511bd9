// Package accounts implements the commands user and apikey, which manage the accounts and API keys of the user module. [Commands]
// lists them, and each command is in the files that begin with its name.
//
// Each subcommand sends a request to the admin port of any running node. That node calls the user module, wherever it runs.
package accounts
