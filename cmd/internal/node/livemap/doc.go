// Package livemap draws the live map of a cluster from what its nodes have counted. It keeps no history.
package livemap
