"""What extends the API: custom resources, aggregated servers, storage version migrations."""
