requests:
  put_bucket_iceberg: {enabled: true}

responses:
  IcebergTable: &table {path: sales/orders, name: sales.orders, kind: table, is_conflict_copy: false}
  IcebergDetails:
    <<: *table
    location: s3://photos/sales/orders
    metadata_location: s3://photos/sales/orders/metadata/v1.metadata.json
    properties: {}
    sql: {}
    snapshot_count: 1
  IcebergColumn: {name: id, type: long, required: true, doc: ""}
  IcebergSnapshot: {id: "3051729675574597004", operation: append, refs: [main], records: 2, files: 1, bytes: 915}
  IcebergRows: {columns: [id], rows: [["1"], ["2"]]}
