import java.util.Random;
import org.apache.iceberg.Schema;
import org.apache.iceberg.catalog.Catalog;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.catalog.ViewCatalog;
import org.apache.iceberg.types.Types;
import org.apache.iceberg.view.BaseView;
import org.apache.iceberg.view.View;
import org.apache.iceberg.view.ViewBuilder;
import org.apache.iceberg.view.ViewMetadataParser;

/** Operations on a view. The REST client has them from Iceberg 1.5. */
public class Views implements Sequences.Subject {
  ViewCatalog catalog;
  TableIdentifier name;

  public String create(Catalog catalog, TableIdentifier name, Random random) {
    this.catalog = (ViewCatalog) catalog;
    this.name = name;
    definition(random).create();
    return "create";
  }

  public String change(Random random) {
    View view = catalog.loadView(name);
    switch (random.nextInt(7)) {
      case 0:
        view.updateProperties().set("version.history.num-entries", "" + random.nextInt(6)).commit();
        return "history";
      case 1:
        view.updateProperties().set("replace.drop-dialect.allowed", "" + (random.nextInt(3) > 0)).commit();
        return "dialects";
      case 2:
        view.updateLocation().setLocation(view.location() + "x").commit();
        return "move";
      default:
        definition(random).replace();
        return "replace";
    }
  }

  public String metadata() {
    return ViewMetadataParser.toJson(((BaseView) catalog.loadView(name)).operations().current());
  }

  /** Each query is new, because Java 1.5 does not log the return to an earlier version. */
  ViewBuilder definition(Random random) {
    Schema schema = new Schema(Types.NestedField.optional(1, "c" + random.nextInt(3), Types.LongType.get()));
    ViewBuilder builder = catalog.buildView(name).withSchema(schema).withDefaultNamespace(name.namespace())
        .withQuery("trino", "SELECT " + random.nextLong());
    return random.nextInt(5) == 0 ? builder.withQuery("spark", "SELECT 1") : builder;
  }
}
