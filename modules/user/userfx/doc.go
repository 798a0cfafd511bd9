// Package userfx declares the user module and its settings. Put [Module] into a program's list of modules, or [With] and [Options] for your
// own roles, routes or mail. Other modules call the user module through its contract, package holon/modules/user. docs/accounts.md is the
// guide, docs/reference/accounts.md has the exact rules, and docs/reference/asvs.md the differences from OWASP ASVS.
package userfx
