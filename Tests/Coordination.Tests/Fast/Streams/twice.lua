return 'streams'
