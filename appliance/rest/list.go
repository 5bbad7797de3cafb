package rest

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"
)

const (
	longList  = 500      // items from which a list is encoded in pieces
	pieceSize = 32 << 10 // bytes
	listStart = `{"items":[`
)

// encode writes the same as [json.Encoder.Encode]. That collects the entire text in a growing buffer, which takes
// several times the megabytes of a long list, so such a list is written in pieces.
func encode(w io.Writer, value any) error {
	items, end := splitList(value)
	if end == nil {
		return json.NewEncoder(w).Encode(value)
	}
	piece := bytes.NewBufferString(listStart)
	encoder := json.NewEncoder(piece)
	for i := range items.Len() {
		if piece.Len() >= pieceSize {
			if _, err := piece.WriteTo(w); err != nil {
				return err
			}
		}
		if err := encoder.Encode(items.Index(i).Addr().Interface()); err != nil {
			return err
		}
		piece.Truncate(piece.Len() - len("\n"))
		if i < items.Len()-1 {
			piece.WriteByte(',')
		}
	}
	piece.Write(end)
	piece.WriteByte('\n')
	_, err := piece.WriteTo(w)
	return err
}

// splitList returns the items of a long list, and its JSON after the last one. A list is a pointer to a struct whose
// JSON begins with its first field, items. For any other value, end is nil.
func splitList(value any) (items reflect.Value, end []byte) {
	list := reflect.Indirect(reflect.ValueOf(value))
	if !list.CanAddr() || list.Kind() != reflect.Struct || list.NumField() == 0 ||
		list.Type().Field(0).Tag.Get("json") != "items" {
		return items, nil
	}
	items = list.Field(0)
	if items.Kind() != reflect.Slice || items.Len() < longList {
		return items, nil
	}
	empty := reflect.New(list.Type())
	empty.Elem().Set(list)
	empty.Elem().Field(0).SetLen(0)
	text, _ := json.Marshal(empty.Interface()) // the caller meets an error again
	end, found := bytes.CutPrefix(text, []byte(listStart))
	if !found {
		return items, nil
	}
	return items, end
}
