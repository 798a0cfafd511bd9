// Package watch streams the registry's catalog to HTTP clients as server-sent events: first a snapshot, and then each change. It is
// internal machinery, and runs on the gateway.
//
// While any client is connected, the [Hub] runs one registry.Follower for all of them. The follower writes into a feed, which encodes
// each change once. Each client has a [Watcher], which copies events from the feed to the client's stream.
package watch
