package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff defines delays that double with each retry. The zero Backoff has no delays.
type Backoff struct {
	First time.Duration // delay before the first retry
	Max   time.Duration // limit of all delays
	// Jitter shortens each delay at random by up to a half, so that the clients of one server do not retry at the same
	// time. It never lengthens a delay, so a deadline that was derived from First and Max still holds.
	Jitter bool
}

// Delay returns the delay before the next retry, given the number of earlier retries.
func (b Backoff) Delay(retries int) time.Duration {
	delay := b.Max
	if doublings := max(retries, 0); b.First <= b.Max>>doublings {
		delay = b.First << doublings
	}
	if b.Jitter {
		delay -= rand.N(delay/2 + 1)
	}
	return delay
}

// Wait is [For] with the result of [Backoff.Delay].
func (b Backoff) Wait(ctx context.Context, retries int) bool { return For(ctx, b.Delay(retries)) }
