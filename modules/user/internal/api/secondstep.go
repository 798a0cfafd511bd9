package api

import (
	"errors"
	"net/http"

	"holon/transport/status"
)

// secondStepError is the response to a sign-in that needs a second factor. The gateway keeps the details of a status.Error to itself,
// but sends the JSON members of an error that has a GetStatus method.
type secondStepError struct {
	Code        string `json:"code"`
	Hint        string `json:"hint"`
	SignInToken string `json:"sign_in_token"`
	Factors     string `json:"factors"`
	message     string
}

func (e *secondStepError) Error() string { return e.message }

func (e *secondStepError) GetStatus() int { return http.StatusUnauthorized }

func (e *secondStepError) GetHeaders() http.Header { return http.Header{"Cache-Control": {"no-store"}} }

// revealSignInToken lets the client have the sign-in token of an error. It returns other errors unchanged.
func revealSignInToken(err error) error {
	e, ok := errors.AsType[*status.Error](err)
	if !ok || e.Details["sign_in_token"] == "" {
		return err
	}
	return &secondStepError{
		Code: e.Reason, Hint: e.Details[status.DetailHint], SignInToken: e.Details["sign_in_token"], Factors: e.Details["factors"],
		message: e.Message,
	}
}
