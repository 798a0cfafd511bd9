// Package mailer sends the mails of all modules, including the user module. It is machinery: authors use package mail.
//
// A [Client] checks each message (draft.go), and passes it to an SMTP server (smtp.go) or writes it into a folder (folder.go). The package
// has no queue. Its errors tell a job or a step whether to try again (errors.go), by whom the server blames (refusal.go).
package mailer
