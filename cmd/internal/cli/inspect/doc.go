// Package inspect has the commands under the heading "See what runs", such as describe, top and members.
//
// Each command reads from the admin port of a running node, and prints text or JSON. describe and explain also work without a node,
// from the program and its settings. Only `registry release` changes the state of the cluster.
//
// Each command has a file with its name. describe_node.go has the part of describe about nodes and their problems.
// explain_proxy_route.go has the part of explain about routes that the gateway proxies.
package inspect
