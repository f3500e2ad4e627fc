return 'locking'
