// Package codec reads and writes the released formats that pack several values into one string.
//
// Each release stores and forwards only the fields that it knows. So newer data was added to older fields, where it survives a rolling
// upgrade, a backup and a return to the release before:
//
//	field                        holds
//	Event.Cause                  CAUSE, "\n" ATTRIBUTES if there are any, and "\n\n" CONTEXT VALUES if there are any
//	Event.Timer                  the id of a timer, or of a staged row
//	Timer.Trace                  TRACEPARENT, and "\n\n" CONTEXT VALUES if there are any
//	the reason of a failure      a sentence with the PAUSE if the handler has requested one, or a mark if it waits aside; then the ERROR
//	Claim.Failure                VERDICT " " REASON, and "\n" ROUND once a delivery has fetched the failure
//	the attribute round          the parts of a [Round]
//
// CONTEXT VALUES include the actor; see callctx.ActorName.
//
// These bytes must never change. Only package model imports this package. It converts the released types to typed values, which all other
// code uses.
package codec
