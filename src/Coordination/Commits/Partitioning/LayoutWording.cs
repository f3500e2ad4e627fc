namespace AspireRedis.Coordination;

/// <summary>Words the texts of <see cref="LayoutFormat"/> for error messages. Nothing here is stored or compared.</summary>
internal static class LayoutWording
{
    public static string OfPlacement(string placement)
    {
        if (LayoutFormat.PartitionsIn(placement) is not { } partitions)
        {
            return placement switch
            {
                LayoutFormat.DefaultPartition => "the default partition",
                LayoutFormat.NameAsKey => "the option UseNameAsKey",
                LayoutFormat.PartitionOfEvent => "no CommitIn",
                _ => $"the partition {placement}",
            };
        }

        var selection = LayoutFormat.SelectorIn(placement) switch
        {
            null => "",
            LayoutFormat.JobArgument => " by the job's argument",
            var property => $" by the property {property}",
        };
        return $"{partitions.Count} partitions '{partitions.Name}'{selection}";
    }
}
