// Package inspect has the commands that show what runs where and how it is doing. None of them changes a node, apart from registry release.
package inspect
