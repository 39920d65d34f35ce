import static org.apache.iceberg.types.Types.NestedField.optional;
import static org.apache.iceberg.types.Types.NestedField.required;

import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.TreeSet;
import org.apache.iceberg.*;
import org.apache.iceberg.catalog.Catalog;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.expressions.Expressions;
import org.apache.iceberg.types.Types;

/** Operations on a table. Its manifests are in memory, and its data files do not exist. */
public class Tables implements Sequences.Subject {
  static final Schema SCHEMA = new Schema(
      required(10, "id", Types.LongType.get()),
      optional(20, "tags", Types.MapType.ofOptional(21, 22, Types.StringType.get(),
          Types.StructType.of(optional(23, "weights", Types.ListType.ofRequired(24, Types.FloatType.get()))))),
      optional(30, "at", Types.TimestampType.withZone()),
      optional(40, "price", Types.DecimalType.of(9, 2), "Without tax"));
  static final List<String> OPERATIONS = List.of(
      "append", "append", "append", "transaction", "race", "stage", "branch", "tag", "remove ref",
      "retention", "rollback", "expire", "expire", "statistics", "add column", "rename column",
      "drop column", "identifier", "partition", "sort", "properties", "upgrade", "move", "replace");

  Catalog catalog;
  TableIdentifier name;
  Random random;

  public String create(Catalog catalog, TableIdentifier name, Random random) {
    this.catalog = catalog;
    this.name = name;
    this.random = random;
    Catalog.TableBuilder builder = definition().withProperty("format-version", pick(List.of("1", "2")));
    if (random.nextBoolean()) {
      builder.create();
      return "create";
    }
    fill(builder.createTransaction());
    return "staged create";
  }

  public String change(Random random) {
    this.random = random;
    Table table = catalog.loadTable(name);
    String operation = table.currentSnapshot() == null ? "append" : pick(OPERATIONS);
    String word = "w" + random.nextInt(1000);
    switch (operation) {
      case "append" -> append(table).commit();
      case "transaction" -> {
        Transaction transaction = table.newTransaction();
        transaction.newDelete().deleteFromRowFilter(Expressions.alwaysTrue()).commit();
        fill(transaction);
      }
      case "race" -> {
        Transaction slow = table.newTransaction();
        append(slow.table()).commit();
        append(catalog.loadTable(name)).toBranch(pick(List.of("main", "audit"))).commit();
        slow.commitTransaction();
      }
      case "stage" -> append(table).stageOnly().commit();
      case "branch" -> append(table).toBranch("audit").commit();
      case "tag" -> table.manageSnapshots().createTag(word, snapshot(table)).commit();
      case "remove ref" -> {
        String ref = pick(new TreeSet<>(table.refs().keySet()));
        ManageSnapshots refs = table.manageSnapshots();
        (table.refs().get(ref).isTag() ? refs.removeTag(ref) : refs.removeBranch(ref)).commit();
      }
      case "retention" -> table.manageSnapshots().setMinSnapshotsToKeep("main", 1 + random.nextInt(3)).commit();
      case "rollback" -> table.manageSnapshots().setCurrentSnapshot(snapshot(table)).commit();
      case "expire" -> table.expireSnapshots().expireSnapshotId(snapshot(table)).cleanExpiredFiles(false).commit();
      case "statistics" -> {
        long id = snapshot(table);
        List<BlobMetadata> blobs = List.of(new GenericBlobMetadata(word, id, 1, List.of(1), Map.of("ndv", "3")));
        StatisticsFile file = new GenericStatisticsFile(id, table.location() + "/" + word, 90, 40, blobs);
        table.updateStatistics().setStatistics(id, file).commit();
      }
      case "add column" -> table.updateSchema().addColumn(word, pick(SCHEMA.columns()).type()).commit();
      case "rename column" -> table.updateSchema().renameColumn(lastColumn(table), word).commit();
      case "drop column" -> table.updateSchema().deleteColumn(lastColumn(table)).commit();
      case "identifier" -> table.updateSchema().setIdentifierFields(List.of("id").subList(0, random.nextInt(2))).commit();
      case "partition" -> {
        if (table.spec().isPartitioned() && random.nextBoolean()) {
          table.updateSpec().removeField(pick(table.spec().fields()).name()).commit();
        } else {
          table.updateSpec().addField(Expressions.bucket("id", 2 + random.nextInt(3))).commit();
        }
      }
      case "sort" -> (random.nextBoolean() ? table.replaceSortOrder().desc("id") : table.replaceSortOrder()).commit();
      case "properties" -> table.updateProperties().set("p" + random.nextInt(3), word).remove("p" + random.nextInt(3))
          .set("write.metadata.previous-versions-max", "" + random.nextInt(9)).commit();
      case "upgrade" -> table.updateProperties().set("format-version", "2").commit();
      case "move" -> table.updateLocation().setLocation(table.location() + word).commit();
      case "replace" -> fill(definition().replaceTransaction());
      default -> throw new AssertionError(operation);
    }
    return operation;
  }

  public String metadata() {
    return TableMetadataParser.toJson(((BaseTable) catalog.loadTable(name)).operations().current());
  }

  Catalog.TableBuilder definition() {
    Catalog.TableBuilder builder = catalog.buildTable(name, SCHEMA);
    if (random.nextBoolean()) {
      builder.withPartitionSpec(PartitionSpec.builderFor(SCHEMA).day("at").build());
    }
    return random.nextBoolean() ? builder : builder.withSortOrder(SortOrder.builderFor(SCHEMA).asc("at").build());
  }

  void fill(Transaction transaction) {
    append(transaction.table()).commit();
    transaction.commitTransaction();
  }

  AppendFiles append(Table table) {
    String path = table.location() + "/data/" + random.nextLong() + ".parquet";
    DataFiles.Builder file = DataFiles.builder(table.spec()).withPath(path).withFileSizeInBytes(100);
    return table.newFastAppend().appendFile(file.withRecordCount(1 + random.nextInt(9)).build());
  }

  long snapshot(Table table) {
    return pick(table.snapshots()).snapshotId();
  }

  /** The first three columns stay, because specs and orders use them. */
  String lastColumn(Table table) {
    List<Types.NestedField> columns = table.schema().columns();
    return columns.get(Math.max(3, columns.size() - 1)).name();
  }

  <T> T pick(Iterable<T> choices) {
    List<T> all = new ArrayList<>();
    choices.forEach(all::add);
    return all.get(random.nextInt(all.size()));
  }
}
