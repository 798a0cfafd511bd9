// Package modulestest runs modules in a test, on the real kernel and real storage, and in every way that a call can travel. Begin with
// [Start] or [Each]; then send requests with [Node.Do], or call methods with [Client]. docs/recipes.md has an example.
//
// It is for tests of a module's contract and routes. Test the rules inside a module with ordinary unit tests.
package modulestest
