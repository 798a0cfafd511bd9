package admin

// PasswordRequest gives the account with this email address a new password.
type PasswordRequest struct {
	Email    string `json:"email"`
	Password string `json:"password"`
}
