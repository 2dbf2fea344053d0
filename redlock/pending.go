package redlock

import (
	"maps"
	"slices"
	"sync"
)

// pendingWork tracks what Shutdown must account for after a lease has ended and left the agenda.
type pendingWork struct {
	mu       sync.Mutex          // acquired after Lease.mu
	running  map[*Lease]struct{} // leases whose Do has not returned
	failures []error             // of calls to Release that failed during Shutdown
}

func (p *pendingWork) add(l *Lease) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[l] = struct{}{}
}

func (p *pendingWork) remove(l *Lease) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, l)
}

// appendRunning appends the running leases that held does not contain yet.
func (p *pendingWork) appendRunning(held []*Lease) []*Lease {
	p.mu.Lock()
	defer p.mu.Unlock()
	ended := maps.Clone(p.running)
	for _, l := range held {
		delete(ended, l)
	}
	return slices.AppendSeq(held, maps.Keys(ended))
}

func (p *pendingWork) recordFailure(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, err)
}

func (p *pendingWork) failedReleases() []error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.failures)
}
