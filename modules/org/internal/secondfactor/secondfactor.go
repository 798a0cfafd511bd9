// Package secondfactor has the rule for an organisation that requires a second factor. Both the gateways and the module's methods apply it.
package secondfactor

import (
	"holon/transport/contract"
	"holon/transport/status"
)

// ErrRequired refuses a member for whom [IsMissing] is true.
var ErrRequired = status.New(status.PermissionDenied, "second_factor_required", "this needs a sign-in with a second factor").
	With(status.DetailHint, "set one up at /users/security, and sign in again")

// IsMissing reports whether a person has signed in without a second factor. API keys and modules do not sign in, and so need none.
func IsMissing(p contract.Principal) bool { return !p.HasSecondFactor && p.Key == "" && !p.Module() }
