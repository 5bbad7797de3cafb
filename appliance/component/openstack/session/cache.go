package session

import "sync"

// Cache keeps one session, because a login is expensive for keystone. Its zero value is empty.
type Cache struct {
	mu      sync.Mutex // guards the fields below
	key     string
	session *Session
}

// Get returns the cached session if it has the key, which identifies its user, address and CA. Otherwise it calls open
// and caches the result. A slow login delays no other caller, so several may run at once.
func (c *Cache) Get(key string, open func() (*Session, error)) (*Session, error) {
	c.mu.Lock()
	cached := c.session
	cachedKey := c.key
	c.mu.Unlock()
	if cached != nil && cachedKey == key {
		return cached, nil
	}
	opened, err := open()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = opened
	c.key = key
	return opened, nil
}

// Forget empties the cache.
func (c *Cache) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.session = nil
}
