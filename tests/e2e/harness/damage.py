"""Changing a stopped member's backend behind its back, as a bad disk would that nobody notices:
through RocksDB's own C interface, so that all checksums of the files fit."""

import ctypes
import ctypes.util

_FAMILIES = (b"default", b"key")


def _library():
    rocks = ctypes.CDLL(ctypes.util.find_library("rocksdb"))
    for name in ("options_create", "readoptions_create", "writeoptions_create",
                 "flushoptions_create", "open_column_families", "create_iterator_cf", "iter_key",
                 "iter_value"):
        getattr(rocks, "rocksdb_" + name).restype = ctypes.c_void_p
    rocks.rocksdb_iter_valid.restype = ctypes.c_ubyte
    return rocks


def change_value(directory, old, new):
    """Puts `new` for `old`, of equal length, into every stored KeyValue that contains it. Returns
    how many were changed."""
    assert len(old) == len(new)
    rocks = _library()
    error = ctypes.c_char_p()
    pointer = ctypes.c_void_p

    def check():
        assert error.value is None, error.value

    options = pointer(rocks.rocksdb_options_create())
    names = (ctypes.c_char_p * 2)(*_FAMILIES)
    settings = (pointer * 2)(options, options)
    families = (pointer * 2)()
    database = pointer(rocks.rocksdb_open_column_families(
        options, directory.encode(), 2, names, settings, families, ctypes.byref(error)))
    check()
    key_family = pointer(families[1])
    found = []
    iterator = pointer(rocks.rocksdb_create_iterator_cf(
        database, pointer(rocks.rocksdb_readoptions_create()), key_family))
    rocks.rocksdb_iter_seek_to_first(iterator)
    size = ctypes.c_size_t()
    while rocks.rocksdb_iter_valid(iterator):
        key = ctypes.string_at(rocks.rocksdb_iter_key(iterator, ctypes.byref(size)), size.value)
        value = ctypes.string_at(rocks.rocksdb_iter_value(iterator, ctypes.byref(size)),
                                 size.value)
        if old in value:
            found.append((key, value.replace(old, new)))
        rocks.rocksdb_iter_next(iterator)
    rocks.rocksdb_iter_destroy(iterator)
    writing = pointer(rocks.rocksdb_writeoptions_create())
    for key, value in found:
        rocks.rocksdb_put_cf(database, writing, key_family, key, ctypes.c_size_t(len(key)), value,
                             ctypes.c_size_t(len(value)), ctypes.byref(error))
        check()
    rocks.rocksdb_flush_cf(database, pointer(rocks.rocksdb_flushoptions_create()), key_family,
                           ctypes.byref(error))
    check()
    for family in families:
        rocks.rocksdb_column_family_handle_destroy(pointer(family))
    rocks.rocksdb_close(database)
    return len(found)
