// Package org is the contract of the org module, which owns a program's tenants: organisations with their members, invitations, API keys
// and host names. A program adds it with orgfx.Module.
//
// Most modules need only [InPath] or [ByHost] for their routes, and [Current] for the organisation of their work. They call the module
// through [Service], [Members], [Invitations] and [Keys], once the program has permitted that with modules.Module.Allow or Grant. A module
// with a Grant has an owner's rights. docs/reference/organisations.md has the exact rules.
package org

import "holon/transport/contract"

//go:generate go run holon/cmd/generate

// Contract lists the methods and topics that the module offers.
var Contract = contract.Contract{Module: "org", Major: 1, Methods: methods,
	Topics: []contract.AnyTopic{
		WasCreated, WasRenamed, SecondFactorWasSet, WasDeleted, WasErased,
		MemberHasJoined, RolesWereChanged, MemberHasLeft, AccountWasDeleted,
		InvitationWasCreated, InvitationWasRevoked, KeyWasCreated, KeyWasRevoked,
	},
}
