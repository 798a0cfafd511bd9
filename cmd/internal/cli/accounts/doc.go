// Package accounts implements the commands user, apikey and org, which manage the accounts and API keys of the user module, and the
// organisations of the org module. [Commands] lists them, and each command is in the files that begin with its name.
//
// Each subcommand sends a request to the admin port of any running node. That node calls the module, wherever it runs.
package accounts
