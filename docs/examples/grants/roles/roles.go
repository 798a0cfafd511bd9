// Package roles names the roles of the foundation's staff. Every account may apply for a grant, and needs no role for that.
package roles

const (
	// Reviewer may read and score submitted applications.
	Reviewer = "reviewer"
	// Officer may read submitted applications, decide on them, and manage the funds.
	Officer = "officer"
)

// Staff lists all roles.
var Staff = []string{Reviewer, Officer}
