package core

import (
	"cmp"
	"context"

	"holon/transport/contract"
	"holon/transport/status"
)

// requireSelfOrAdmin fails unless the caller is the owner of the account with this ID, or an admin. It does not check whether the
// account exists, so its error cannot reveal which accounts exist.
func requireSelfOrAdmin(ctx context.Context, id string) error {
	p := contract.PrincipalOf(ctx)
	if p.Subject != "" && (p.Subject == id || p.Admin()) {
		return nil
	}
	return status.New(status.PermissionDenied, "", "only the account itself or an admin may do this")
}

// requireSignedInSelfOrAdmin protects the operations that control access to an account. It accepts only the account's owner and
// admins. It rejects API keys and the tokens of external identity providers, whatever their scopes and roles are.
func requireSignedInSelfOrAdmin(ctx context.Context, id string) error {
	if p := contract.PrincipalOf(ctx); p.Key != "" || p.External() {
		return status.New(status.PermissionDenied, "sign_in_required", "an API key or a token of another issuer may not do this").
			With(status.DetailHint, "sign in with an email address and a password")
	}
	return requireSelfOrAdmin(ctx, id)
}

// requireSelfOrModule accepts the account's signed-in owner, and modules that the program has permitted with Module.Grant. It rejects
// all other users, even admins.
func requireSelfOrModule(ctx context.Context, id string) error {
	if p := contract.PrincipalOf(ctx); p.Subject != id && !p.Module() {
		return status.New(status.PermissionDenied, "", "only the account itself may do this")
	}
	return requireSignedInSelfOrAdmin(ctx, id)
}

// requireSignedInAdmin accepts admins, but not those of external identity providers.
func requireSignedInAdmin(ctx context.Context) error {
	return cmp.Or(requireAdmin(ctx), requireSignedInSelfOrAdmin(ctx, ""))
}

func requireAdmin(ctx context.Context) error {
	if contract.PrincipalOf(ctx).Admin() {
		return nil
	}
	return status.New(status.PermissionDenied, "", "only an admin may do this").
		With(status.DetailHint, "the operator can make an account an admin, from its next sign-in on")
}
