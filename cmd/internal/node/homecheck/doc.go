// Package homecheck checks with the cluster that a node's stores hold the valid data of their modules, and explains a refusal. Package
// cluster decides which node is a module's home.
package homecheck
