# The first release refuses settings that it does not know.
settings: { TIDEMARK_STORE_GRACE_SECS: '' }
