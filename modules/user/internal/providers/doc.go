// Package providers signs users in through identity providers, and keeps the identities that are linked to accounts. It is internal to
// the user module. Package idp speaks to the providers.
//
// A flow has three steps, each of which any replica can take:
//
//  1. The page gets a ticket with the flow's secrets, and the provider's URL. The URL's state is a second ticket, which has only the
//     flow's ID and its site.
//  2. The provider sends the browser to the callback on the main site. The callback encrypts the provider's response, and redirects to the
//     site in the state. It gives nobody a session, because it cannot know whether this browser has begun the flow.
//  3. The page posts its ticket and the response, which must have the same ID. Only now is the code exchanged, and anything stored.
//
// An identity is a subject at an issuer. Its address never leads to an existing account: linking needs a sign-in to that account.
package providers
