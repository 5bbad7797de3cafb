package kube

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"
)

const (
	relistDelay = 2 * time.Second
	maxEvent    = 4 << 20 // bytes; a Kubernetes object has at most 1.5 MB
)

// Informer caches all objects of one kind and updates them with a watch.
type Informer[T any] struct {
	path   string
	name   func(*T) Meta
	notify chan<- struct{}

	mu    sync.Mutex // guards items
	items map[string]T
}

// NewInformer returns an empty cache of the objects at a path. metadata returns the metadata of an object. Each change
// sends to notify, unless that would block.
func NewInformer[T any](path string, metadata func(*T) Meta, notify chan<- struct{}) *Informer[T] {
	return &Informer[T]{path: path, name: metadata, notify: notify}
}

// ListByName returns all objects at a path, by namespace/name or by name. It reads them in pages.
func ListByName[T any](ctx context.Context, c *Client, path string, metadata func(*T) Meta) (map[string]T, error) {
	all := NewInformer(path, metadata, nil)
	_, err := all.list(ctx, c)
	return all.items, err
}

// All returns a copy of the objects, and whether the cache has synced.
func (c *Informer[T]) All() (map[string]T, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make(map[string]T, len(c.items))
	for key, value := range c.items {
		out[key] = value
	}
	return out, c.items != nil
}

func (c *Informer[T]) changed() {
	select {
	case c.notify <- struct{}{}:
	default:
	}
}

// Run lists and watches until ctx is canceled (Kubernetes API concepts, "Efficient detection of changes").
func (c *Informer[T]) Run(ctx context.Context, api *Client, onError func(error)) {
	for ctx.Err() == nil {
		version, err := c.list(ctx, api)
		for err == nil {
			version, err = c.watch(ctx, api, version)
		}
		onError(err)
		timer := time.NewTimer(relistDelay)
		select {
		case <-ctx.Done():
		case <-timer.C:
		}
		timer.Stop()
	}
}

func (c *Informer[T]) key(item *T) string {
	m := c.name(item)
	if m.Namespace == "" {
		return m.Name
	}
	return m.Namespace + "/" + m.Name
}

const pageSize = 500 // objects; all pods of a large cluster would be many megabytes

func (c *Informer[T]) list(ctx context.Context, api *Client) (version string, err error) {
	items := map[string]T{}
	for next := ""; ; {
		page := struct {
			Metadata struct {
				ResourceVersion string `json:"resourceVersion"`
				Continue        string `json:"continue"`
			} `json:"metadata"`
			Items []T `json:"items"`
		}{}
		path := fmt.Sprintf("%s?limit=%d&continue=%s", c.path, pageSize, url.QueryEscape(next))
		if err := api.Get(ctx, path, &page); err != nil {
			return "", err
		}
		for i := range page.Items {
			items[c.key(&page.Items[i])] = page.Items[i]
		}
		next = page.Metadata.Continue
		if next == "" {
			version = page.Metadata.ResourceVersion
			break
		}
	}
	c.mu.Lock()
	c.items = items
	c.mu.Unlock()
	c.changed()
	return version, nil
}

// watch applies changes after a resource version until the server closes the stream, which it does every few minutes.
func (c *Informer[T]) watch(ctx context.Context, api *Client, version string) (string, error) {
	response, err := api.send(ctx, http.MethodGet, c.path+"?watch=1&allowWatchBookmarks=true&resourceVersion="+version,
		"", nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(response.Body)
	for {
		event := struct {
			Type   string          `json:"type"`
			Object json.RawMessage `json:"object"`
		}{}
		err := decoder.Decode(&event)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return version, nil
		}
		if err != nil {
			return "", err
		}
		version, err = c.applyEvent(event.Type, event.Object, version)
		if err != nil {
			return "", err
		}
	}
}

// applyEvent applies one watch event to the cache.
func (c *Informer[T]) applyEvent(kind string, text []byte, version string) (string, error) {
	if len(text) > maxEvent || kind == "ERROR" {
		return "", fmt.Errorf("cannot watch %s: %s", c.path, bytes.TrimSpace(text[:min(len(text), 300)]))
	}
	at := struct {
		Metadata struct {
			ResourceVersion string `json:"resourceVersion"`
		} `json:"metadata"`
	}{}
	if err := json.Unmarshal(text, &at); err != nil {
		return "", err
	}
	if kind == "BOOKMARK" {
		return at.Metadata.ResourceVersion, nil
	}
	var item T
	if err := json.Unmarshal(text, &item); err != nil {
		return "", err
	}
	c.mu.Lock()
	if c.items == nil {
		c.items = map[string]T{}
	}
	if kind == "DELETED" {
		delete(c.items, c.key(&item))
	} else {
		c.items[c.key(&item)] = item
	}
	c.mu.Unlock()
	c.changed()
	return at.Metadata.ResourceVersion, nil
}
