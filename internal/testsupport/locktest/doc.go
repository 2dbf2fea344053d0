// Package locktest provides fixtures and assertions for the tests of package redlock.
//
// [Run] starts a [Cluster] of in-memory masters on the virtual clock of [testing/synctest]. Each [Client] reaches each
// master through its own [Link], which records calls and injects faults. A [Checker] verifies mutual exclusion, token
// order and FIFO order. [Open] and its variants connect to real servers instead.
package locktest
