// Package accounts has the commands for the accounts and API keys of the user module.
package accounts
